import java.net.URLEncoder;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.util.Scanner;

/** JDBC as a shell: see recipes.ts. */
public class Shell {
  static String run(Connection db, String[] order) throws SQLException {
    if (order[0].equals("begin")) db.setAutoCommit(false);
    else if (order[0].matches("commit|rollback")) {
      try {
        if (order[0].equals("commit")) db.commit();
        else db.rollback();
      } finally {
        db.setAutoCommit(true);
      }
    } else if (!order[0].equals("lend")) {
      try (PreparedStatement statement = db.prepareStatement(order[0].replace("$1", "?"))) {
        if (order.length > 1) statement.setString(1, order[1]);
        if (!statement.execute()) return "";
        ResultSet rows = statement.getResultSet();
        rows.next();
        return rows.getString(1);
      }
    }
    return "";
  }

  public static void main(String[] args) throws Exception {
    String url = String.format("jdbc:postgresql://127.0.0.1:%s/%s?options=%s&sslmode=verify-full&sslrootcert=%s",
        args[0], args[1].replace("/", "%2F"), URLEncoder.encode(args[2], "UTF-8"), args[3]);
    try (Connection db = DriverManager.getConnection(url, "app", System.getenv("PGPASSWORD"))) {
      for (Scanner input = new Scanner(System.in); input.hasNextLine(); ) {
        try {
          System.out.println(run(db, input.nextLine().split("\t")));
        } catch (SQLException error) {
          System.out.println(error.getSQLState());
        }
      }
    }
  }
}
